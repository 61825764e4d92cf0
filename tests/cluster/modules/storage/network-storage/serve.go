package main

import (
	"context"
	"errors"
	"io/fs"
	"log"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

func controllerServices(c *controller) func(*grpc.Server) {
	return func(server *grpc.Server) {
		csi.RegisterIdentityServer(server, identity{})
		csi.RegisterControllerServer(server, c)
	}
}

// The kubelet finds the socket in its plugin directory, registers what answers there, and uses the same socket from then on.
func nodeServices(n *node, socket string) func(*grpc.Server) {
	return func(server *grpc.Server) {
		csi.RegisterIdentityServer(server, identity{})
		csi.RegisterNodeServer(server, n)
		registration.RegisterRegistrationServer(server, registrar{socket: socket})
	}
}

// Serve listens until it is killed, which is how everything of a cluster ends: the socket of the last time is still there.
func serve(socket string, register func(*grpc.Server)) error {
	if err := os.MkdirAll(filepath.Dir(socket), 0o750); err != nil {
		return err
	}
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(logged))
	register(server)
	return server.Serve(listener)
}

// Logged writes down what is done to volumes and what failed. Questions come every few seconds and are left out.
func logged(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	response, err := handler(ctx, request)
	method := path.Base(info.FullMethod)
	switch {
	case err != nil:
		log.Printf("%s {%v}: %v", method, request, err)
	case strings.HasSuffix(method, "Volume"), strings.HasSuffix(method, "Snapshot"):
		log.Printf("%s {%v}", method, request)
	}
	return response, err
}
