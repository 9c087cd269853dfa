// Serves the CSI mock driver of the Kubernetes project on $CSI_ENDPOINT. That driver checks the arguments of each call.
// This program adds what makes it a storage system that all nodes of a test share, in the directory -dir:
//
//	data/VOLUME        the volume's files, which are bind-mounted
//	data/VOLUME.device a link to the device that is the volume for block access
//	calls.jsonl        one line for each call that has ended, and one for each call that is held
//	fail-METHOD        the method fails with the gRPC status number in this file, and has no effect
//	hold-before-METHOD the call waits, before it has its effect, until this file is removed
//	hold-after-METHOD  the same after its effect, before the response
//
// It also has traits of drivers that people use. Like ceph-csi, it stages read-only for a reader, and skips a path that is
// mounted. Like csi-driver-nfs, it lists its controller service in every role. The flag -kind chooses the others:
//
//	attached  a controller must attach a volume before a node mounts it, as with the disks of Amazon and Hetzner
//	shares    a node mounts a volume without a controller, as with csi-driver-nfs
//	local     the same, but a volume is created on the controller's own node whatever the request says, and is mounted
//	          only with the context that CreateVolume returned, as with local-hostpath of democratic-csi
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"net"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/protoadapt"
	"k8s.io/kubernetes/test/e2e/storage/drivers/csi-test/mock/service"
)

var (
	directory = flag.String("dir", "/storage", "the directory that all instances share")
	node      = flag.String("node", "", "the name of the node")
	kind      = flag.String("kind", "attached", "attached, shares or local")
	// The volumes that have a call in progress.
	busy sync.Map
)

func main() {
	flag.Parse()
	listener, err := net.Listen("unix", strings.TrimPrefix(os.Getenv("CSI_ENDPOINT"), "unix://"))
	if err != nil {
		log.Fatal(err)
	}
	driver := service.New(service.Config{
		DriverName: service.Name, NodeExpansionRequired: true, DisableAttach: *kind != "attached", EnableTopology: *kind == "local",
	})
	server := grpc.NewServer(grpc.UnaryInterceptor(intercept))
	csi.RegisterIdentityServer(server, driver)
	csi.RegisterControllerServer(server, driver)
	csi.RegisterNodeServer(server, driver)
	log.Fatal(server.Serve(listener))
}

func intercept(ctx context.Context, request any, info *grpc.UnaryServerInfo, driver grpc.UnaryHandler) (any, error) {
	method := path.Base(info.FullMethod)
	arguments, _ := protojson.MarshalOptions{UseProtoNames: true}.Marshal(protoadapt.MessageV2Of(request.(protoadapt.MessageV1)))
	record := func(outcome string) {
		file, err := os.OpenFile(path.Join(*directory, "calls.jsonl"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		if err != nil {
			log.Fatal(err)
		}
		defer file.Close()
		json.NewEncoder(file).Encode(map[string]any{
			"node": *node, "kind": *kind, "pid": os.Getpid(), "method": method, "request": json.RawMessage(arguments), "outcome": outcome,
		})
	}
	hold := func(when string) {
		file := path.Join(*directory, "hold-"+when+"-"+method)
		if exists(file) {
			record("held")
		}
		for exists(file) {
			time.Sleep(10 * time.Millisecond)
		}
	}

	// The specification lets a plugin refuse a second call for a volume, which an orchestrator makes after a crash.
	if call, ok := request.(interface{ GetVolumeId() string }); ok {
		if _, isBusy := busy.LoadOrStore(call.GetVolumeId(), true); isBusy {
			record(codes.Aborted.String())
			return nil, status.Error(codes.Aborted, "an operation is pending for the volume")
		}
		defer busy.Delete(call.GetVolumeId())
	}
	hold("before")
	if text, err := os.ReadFile(path.Join(*directory, "fail-"+method)); err == nil {
		number, _ := strconv.Atoi(string(text))
		record(codes.Code(number).String())
		// Real plugins quote their arguments too, secrets included.
		return nil, status.Errorf(codes.Code(number), "failed on purpose: %s", arguments)
	}
	response, err := perform(ctx, request, driver)
	record(status.Code(err).String())
	hold("after")
	return response, err
}

func perform(ctx context.Context, request any, driver grpc.UnaryHandler) (response any, err error) {
	switch call := request.(type) {
	// The driver knows only one node.
	case *csi.ControllerPublishVolumeRequest:
		call.NodeId = service.Name
	case *csi.ControllerUnpublishVolumeRequest:
		call.NodeId = service.Name
	case *csi.NodeStageVolumeRequest:
		if *kind == "local" && call.VolumeContext["host"] != *node {
			err = status.Error(codes.InvalidArgument, "the volume's context does not name this node")
		}
	case *csi.NodeUnpublishVolumeRequest:
		err = unmount(call.TargetPath)
	case *csi.NodeUnstageVolumeRequest:
		err = unmount(call.StagingTargetPath)
	}
	if err != nil {
		return nil, err
	}
	if response, err = driver(ctx, request); err != nil {
		return nil, err
	}
	switch call := request.(type) {
	case *csi.NodeGetInfoRequest:
		response.(*csi.NodeGetInfoResponse).NodeId = "storage-" + *node
		if *kind == "local" {
			response.(*csi.NodeGetInfoResponse).AccessibleTopology = ownTopology()
		}
	case *csi.CreateVolumeRequest:
		if *kind == "local" {
			volume := response.(*csi.CreateVolumeResponse).Volume
			volume.AccessibleTopology = []*csi.Topology{ownTopology()}
			volume.VolumeContext["host"] = *node
		}
	case *csi.NodeStageVolumeRequest:
		if call.VolumeCapability.GetBlock() == nil {
			data := path.Join(*directory, "data", call.VolumeId)
			err = errors.Join(os.MkdirAll(data, 0o777), os.Chmod(data, 0o777), stage(data, call))
		}
	case *csi.NodePublishVolumeRequest:
		if call.VolumeCapability.GetBlock() == nil {
			err = bind(call.StagingTargetPath, call.TargetPath)
		} else {
			// The driver has made a directory, but a device is mounted on a file.
			device := path.Join(*directory, "data", call.VolumeId+".device")
			err = errors.Join(os.Remove(call.TargetPath), os.WriteFile(call.TargetPath, nil, 0o600), bind(device, call.TargetPath))
		}
	}
	return response, err
}

func ownTopology() *csi.Topology {
	return &csi.Topology{Segments: map[string]string{"host": *node}}
}

func stage(data string, call *csi.NodeStageVolumeRequest) error {
	if isMounted(call.StagingTargetPath) {
		return nil
	}
	capability := call.VolumeCapability
	isReader := strings.HasSuffix(capability.AccessMode.Mode.String(), "READER_ONLY") || slices.Contains(capability.GetMount().MountFlags, "ro")
	if err := bind(data, call.StagingTargetPath); err != nil || !isReader {
		return err
	}
	return syscall.Mount("", call.StagingTargetPath, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, "")
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func isMounted(point string) bool {
	table, _ := os.ReadFile("/proc/self/mountinfo")
	return strings.Contains(string(table), " "+point+" ")
}

func bind(source, point string) error {
	if isMounted(point) {
		return nil
	}
	return syscall.Mount(source, point, "", syscall.MS_BIND, "")
}

func unmount(point string) error {
	if !isMounted(point) {
		return nil
	}
	return syscall.Unmount(point, 0)
}
